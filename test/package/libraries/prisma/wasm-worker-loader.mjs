/** Loads Prisma 5's WebAssembly engine on Node.js. The generated file of this name needs a bundler. */
import { readFileSync } from 'node:fs'

const bytes = readFileSync(new URL('query_engine_bg.wasm', import.meta.url))

// oxlint-disable-next-line import/no-default-export -- the generated client imports it.
export default { default: new WebAssembly.Module(bytes) }
