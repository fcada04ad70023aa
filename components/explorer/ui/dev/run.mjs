// The page as it was last built, in front of `vivace demo`.
//   node dev/run.mjs [PORT]
import { dist } from './backend.mjs'
import { startDemo } from './demo.mjs'
import { startFront } from './front.mjs'

const backend = await startDemo()
const front = await startFront({ dist, backend: backend.url, port: Number(process.argv[2] ?? 3300) })
console.log(front.url)

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    front.close()
    await backend.stop()
  })
}
