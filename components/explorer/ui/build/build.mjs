// Builds the page into dist/, or into another folder.
//   node build/build.mjs [FOLDER]
import { resolve } from 'node:path'
import { build } from 'vite'
import { dist } from '../dev/backend.mjs'
import { pack } from './pack.mjs'

const folder = resolve(process.argv[2] ?? dist)
await build({ build: { outDir: folder, emptyOutDir: true } })
pack(folder)
