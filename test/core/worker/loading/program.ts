/**
 * Imports the library and starts a worker, and prints which files were loaded after each step. It also runs against
 * the packed package, so it may import only public entry points.
 */
import { registerHooks } from 'node:module'

const urls = new Set<string>()
registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context)
    if (resolved.url.startsWith('file:')) urls.add(resolved.url)
    return resolved
  },
})

const { job, startWorker } = await import('holdfast')
const imported = [...urls]
const worker = await startWorker({ jobs: [job({ name: 'welcome', run() {} })] })
console.log(JSON.stringify({ imported, started: [...urls] }))
await worker.drain()
