storage: {trace: {backend: local, local: {path: /x}}}
server:
  http_listen_port: 3200 
  log_level : info
shutdown_delay: 5 s
