storage: {trace: {backend: local, local: {path: /blocks}}}
explorer:
  links:
    - {name: Logs, url: "ftp://logs.example/{traceId}"}
    - {url: "https://{resource.host.name}/metrics"}
