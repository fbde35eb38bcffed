/**
 * Compiles WebAssembly synchronously. V8 would otherwise compile it on other threads, and settle the promise at a time
 * that the seed does not control.
 */
import { patchInProcess } from '../sockets/node-api.ts'
import type { Patch } from './patch.ts'

/** The constructors that are used here. The typings of Node.js do not declare this global. */
interface WebAssemblyApi {
  readonly Module: new (...args: readonly unknown[]) => object
  readonly Instance: new (module: object, imports: unknown) => object
}

/** Returns the patches for the asynchronous functions. */
export function webAssemblyPatches(): readonly Patch[] {
  const api: WebAssemblyApi | undefined = Reflect.get(globalThis, 'WebAssembly')
  // `--jitless` removes it.
  if (api === undefined) return []
  const compile = (...args: readonly unknown[]): object => new api.Module(...args)
  const instantiate = (source: unknown, imports: unknown, options: unknown): object => {
    if (source instanceof api.Module) return new api.Instance(source, imports)
    const module = compile(source, options)
    return { module, instance: new api.Instance(module, imports) }
  }
  return [
    patchInProcess(api, 'compile', async (_, __, args) => compile(...args)),
    patchInProcess(api, 'instantiate', async (_, __, [source, imports, options]) =>
      instantiate(source, imports, options),
    ),
    patchInProcess(api, 'compileStreaming', async (_, __, [response, options]) =>
      compile(await readBytes(response), options),
    ),
    patchInProcess(api, 'instantiateStreaming', async (_, __, [response, imports, options]) =>
      instantiate(await readBytes(response), imports, options),
    ),
  ]
}

async function readBytes(given: unknown): Promise<ArrayBuffer> {
  const response = await given
  if (response instanceof Response && response.ok) return response.arrayBuffer()
  throw new TypeError('The source of a WebAssembly module must be a successful `Response`.')
}
