FROM python:3.13-alpine
WORKDIR /app
COPY service.py fixed.py ./
ENV BIND_ADDRESS=0.0.0.0
EXPOSE 8000
CMD ["python3", "service.py"]
