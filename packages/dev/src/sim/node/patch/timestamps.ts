/**
 * Patches the objects that Node.js stamps with the real time when it creates them: events, files and ZIP entries.
 */
import nodeBuffer from 'node:buffer'
import nodeZlib from 'node:zlib'
import type { Patch } from './patch.ts'
import { replaceConstructor, replaceFunction, replaceGetter } from './replace.ts'
import { monotonic, now } from './time.ts'

/** Each takes a name, the content and the options. */
const ZIP_ENTRY_FACTORIES = ['create', 'createSync', 'createStream', 'createSymlink']

/** The precision of the times in a ZIP archive. */
const ZIP_TICK_MS = 2_000

const eventTimes = new WeakMap<object, number>()

/** Returns the patches for the default timestamps. */
export function timestampPatches(): readonly Patch[] {
  return [
    // Node.js creates most events without the global class, so an event gets its time when that is first read.
    ...replaceGetter(Event.prototype, 'timeStamp', ({ self }) =>
      eventTimes.getOrInsertComputed(Object(self), monotonic),
    ),
    ...replaceConstructor(
      globalThis.File === nodeBuffer.File ? [nodeBuffer, globalThis] : [nodeBuffer],
      'File',
      (args) => withDefaultOption(args, 'lastModified', now()),
    ),
    ...zipPatches(),
  ]
}

function zipPatches(): readonly Patch[] {
  const exported: unknown = Reflect.get(nodeZlib, 'ZipEntry')
  if (typeof exported !== 'function') return []
  // While the class is experimental, Node.js exports a subclass that warns, and uses the base class itself.
  return [exported, Object.getPrototypeOf(exported)].flatMap((target: object) =>
    ZIP_ENTRY_FACTORIES.flatMap((key) =>
      replaceFunction(target, key, ({ real, args }) => {
        const modified = new Date(Math.floor(now() / ZIP_TICK_MS) * ZIP_TICK_MS)
        return real(...withDefaultOption(args, 'modified', modified))
      }),
    ),
  )
}

/** Fills in an option of the third argument. A call that lacks a required argument is left to fail. */
function withDefaultOption(
  args: readonly unknown[],
  key: string,
  value: unknown,
): readonly unknown[] {
  const [first, second, given] = args
  const options: object = Object(given)
  if (args.length < 2 || Reflect.get(options, key) !== undefined) return args
  // The options may be getters, as when they are a `Blob`.
  const completed = new Proxy(
    {},
    { get: (_, name): unknown => (name === key ? value : Reflect.get(options, name)) },
  )
  return [first, second, completed]
}
