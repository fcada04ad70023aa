target: metric-generator
storage: {trace: {backend: local, local: {path: /x}}}
