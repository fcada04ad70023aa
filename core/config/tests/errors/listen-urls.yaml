storage: {trace: {backend: local, local: {path: /x}}}
server: {http_listen_address: "http://127.0.0.1", grpc_listen_address: "127.0.0.1:9095"}
distributor:
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "[::1]:4317"}
        http: {endpoint: "http://127.0.0.1:4318"}
