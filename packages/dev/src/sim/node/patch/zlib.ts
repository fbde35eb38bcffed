/**
 * Makes `node:zlib` deterministic, by doing the work of its thread pool synchronously.
 *
 * Every asynchronous API, including streams and `CompressionStream`, ends in the `write` method of a
 * native handle. It is replaced by `writeSync`, whose completion is reported one simulated
 * millisecond later.
 */
import nodeZlib from 'node:zlib'
import { currentExecutionContext, runOutsideSimulation } from '../../kernel/current-process.ts'
import { IO_DURATION_MS } from './deterministic-io.ts'
import type { Patch } from './patch.ts'

type Method = (this: Handle, ...args: unknown[]) => unknown

/** The native object behind a stream. */
interface Handle {
  readonly init: Method
  readonly write: Method
  readonly writeSync: Method
}

const FACTORIES = [
  'createGzip',
  'createBrotliCompress',
  'createBrotliDecompress',
  'createZstdCompress',
  'createZstdDecompress',
] as const

/** The function that each handle calls when a write has completed. */
const completions = new WeakMap<Handle, unknown>()

let prototypes: readonly Handle[] | undefined

/** Returns the patches for each kind of handle. */
export function zlibPatches(): readonly Patch[] {
  prototypes ??= runOutsideSimulation(() => FACTORIES.map(findHandlePrototype))
  return prototypes.flatMap((target) => {
    const real = { init: target.init, write: target.write }
    function init(this: Handle, ...args: unknown[]): unknown {
      completions.set(
        this,
        args.find((each) => typeof each === 'function'),
      )
      return real.init.apply(this, args)
    }
    function write(this: Handle, ...args: unknown[]): unknown {
      const actor = currentExecutionContext()
      const complete = completions.get(this)
      if (actor === undefined || typeof complete !== 'function') return real.write.apply(this, args)
      this.writeSync(...args)
      return actor.programTimers.after(IO_DURATION_MS, () => Reflect.apply(complete, this, []))
    }
    return [
      { target, key: 'init', value: init },
      { target, key: 'write', value: write },
    ]
  })
}

function findHandlePrototype(factory: (typeof FACTORIES)[number]): Handle {
  const stream = nodeZlib[factory]()
  // Node.js does not export the classes of its handles.
  const prototype = Object.getPrototypeOf(Reflect.get(stream, '_handle')) as Handle
  stream.close()
  return prototype
}
