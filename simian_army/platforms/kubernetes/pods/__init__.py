"""Follow what happens to pods during a fault."""
