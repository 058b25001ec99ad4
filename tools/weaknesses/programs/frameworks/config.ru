# A Rack application with ActiveRecord's default pool. ADVISED adds a deadline that also discards the connection.
require "active_record"
require "json"
require "timeout"

ActiveRecord::Base.establish_connection(ENV.fetch("DATABASE_URL"))

class Product < ActiveRecord::Base
end

# Ends each request after 3 s, because libpq has no read timeout.
class Deadline
  # With an error class, the pool sees an interrupted checkout fail, and removes that connection.
  Exceeded = Class.new(StandardError)

  def initialize(app)
    @app = app
  end

  def call(env)
    Timeout.timeout(3, Exceeded) { @app.call(env) }
  rescue Exceeded, ActiveRecord::StatementInvalid # the latter wraps an error that is raised during a query
    ActiveRecord::Base.connection_pool.active_connection?&.throw_away!
    [503, {}, []]
  end
end

# Returns the connection to the pool after each request, as Rails does.
class ReleaseConnection
  def initialize(app)
    @app = app
  end

  def call(env)
    @app.call(env)
  ensure
    ActiveRecord::Base.clear_active_connections!
  end
end

use ReleaseConnection
use Deadline if ENV["ADVISED"]

map("/healthz") { run ->(_) { [200, {}, ["ok"]] } }
map("/products") { run ->(_) { [200, {}, [JSON.generate(Product.pluck(:name))]] } }
