/**
 * Finds the source location of a function through the V8 inspector, since JavaScript does not
 * expose it.
 */
import { mainRealm } from 'holdfast/internal'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { toOriginalStack } from '../loader/source-maps.ts'

/**
 * The inspector can only reach a value through an expression, so the function is briefly stored in
 * a global with this name.
 */
const GLOBAL_NAME = 'holdfastInspectedFunction'

/** The part of the response to `Runtime.getProperties` that holds `[[FunctionLocation]]`. */
interface Properties {
  readonly internalProperties?: readonly {
    readonly name: string
    readonly value?: {
      readonly value?: {
        readonly scriptId: string
        readonly lineNumber: number
        readonly columnNumber: number
      }
    }
  }[]
}

const definitions = new WeakMap<object, string | undefined>()

/**
 * Returns a location such as `file:///srv/app.ts:12:3`, or `undefined` for a native or bound
 * function.
 */
export function findFunctionLocation(fn: object): string | undefined {
  if (!definitions.has(fn) && process.features.inspector) {
    const definition = runOutsideSimulation(() => inspect(fn))
    definitions.set(fn, definition)
  }
  return definitions.get(fn)
}

function inspect(fn: object): string | undefined {
  // Loaded here because importing it throws in a Node.js that was built without the inspector.
  const session = new (process.getBuiltinModule('node:inspector').Session)()
  let definition: string | undefined
  session.connect()
  Reflect.set(mainRealm(), GLOBAL_NAME, fn)
  try {
    // A session with the current thread calls back synchronously.
    session.post('Runtime.evaluate', { expression: GLOBAL_NAME }, (_, { result }) => {
      const target = { objectId: result.objectId ?? '', ownProperties: true }
      session.post('Runtime.getProperties', target, (__, properties) => {
        // The typings of Node.js do not describe this response.
        const { internalProperties = [] } = properties as Properties
        const at = internalProperties.find(({ name }) => name === '[[FunctionLocation]]')?.value
          ?.value
        if (at === undefined) return
        // `Debugger.enable` also lists the scripts, but it discards PGlite's optimized WebAssembly.
        session.post('Profiler.getBestEffortCoverage', (___, { result: scripts }) => {
          const script = scripts.find(({ scriptId }) => scriptId === at.scriptId)
          definition =
            script && toOriginalStack(`${script.url}:${at.lineNumber + 1}:${at.columnNumber + 1}`)
        })
      })
    })
  } finally {
    Reflect.deleteProperty(mainRealm(), GLOBAL_NAME)
    session.disconnect()
  }
  return definition
}
