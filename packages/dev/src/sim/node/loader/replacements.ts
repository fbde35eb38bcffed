/**
 * The packages that the loader treats specially: development tools and monitoring agents that have
 * nothing to do in a simulation, and packages that can be loaded only once.
 */
import { Writable } from 'node:stream'

const noop = (): void => {}

/** Tools such as MikroORM's read the compiler options from the service that `ts-node` returns. */
const register = (): object => ({ config: { options: {} }, enabled: noop, unregister: noop })

/** The registry already compiles TypeScript, resolves aliases and maps stack traces. */
const COMPILER_HOOK =
  /^(?:(?:ts-node|tsx|@swc-node\/register|@swc\/register|@babel\/register|babel-register|esbuild-register|source-map-support)(?:\/.*)?|tsconfig-paths\/register(?:\.js)?)$/

/** True for a module that makes Node.js compile the project's files. */
export function isCompilerHook(specifier: string): boolean {
  return COMPILER_HOOK.test(specifier) && !specifier.startsWith('source-map-support')
}

/** Modules that only start an agent. */
const AGENT_STARTER = /^(?:dd-trace\/init|@opentelemetry\/auto-instrumentations-node\/register)$/

/** Returns a function that creates the exports to use in place of a package, if there are any. */
export function findReplacement(
  specifier: string,
): ((process: NodeJS.Process) => unknown) | undefined {
  if (specifier === 'thread-stream') return createTransportClass
  // Command-line tools such as Knex's start a process to list the flags of V8.
  if (specifier === 'v8flags')
    return () => (done: (error: null, flags: []) => void) => done(null, [])
  if (specifier === '@sentry/profiling-node')
    return () => ({ nodeProfilingIntegration: noop, ProfilingIntegration: Object })
  if (COMPILER_HOOK.test(specifier) || AGENT_STARTER.test(specifier))
    return () => Object.assign(() => {}, { register, install: noop })
  return undefined
}

/** Pino runs its transports in a thread. This class writes their input to standard output. */
function createTransportClass({ stdout }: NodeJS.Process): unknown {
  return class Transport extends Writable {
    readonly ready = true
    readonly ref = noop
    readonly unref = noop
    readonly flushSync = noop

    constructor() {
      super({ write: (chunk: Buffer, _, done) => void stdout.write(chunk, done) })
    }

    flush(done?: () => void): void {
      done?.()
    }
  }
}

/**
 * `reflect-metadata` adds itself to the global `Reflect` each time that it is evaluated. It stores
 * metadata by class, so processes that share it do not share state. The MIME packages are constant
 * tables, and building them was half the cost of starting an Express application.
 */
export function isSharedPackage(path: string): boolean {
  return /\/node_modules\/(?:reflect-metadata|mime-types|mime-db)\//.test(path)
}

const SENTRY =
  /\/node_modules\/@sentry\/(?:node|nestjs)\/(?:build\/)?(?:cjs|esm|dist)\/(?:runtime\/)?index\.js$/
const OPENTELEMETRY_SDK = /\/node_modules\/@opentelemetry\/sdk-node\/build\/src\/sdk\.js$/
const NEST_OBSERVE = /\/node_modules\/@nestjs\/observe\/dist\/agent\/observe-agent\.worker\.js$/

/**
 * Keeps monitoring agents from starting. They are designed to do nothing until they are
 * started, so the rest of their API is the real one.
 */
export function adjustPackage(module: { readonly filename: string; exports: unknown }): void {
  const path = module.filename
  if (SENTRY.test(path)) {
    const init = { value: noop, enumerable: true }
    module.exports = Object.create(null, {
      ...Object.getOwnPropertyDescriptors(module.exports),
      init,
    })
  }
  if (OPENTELEMETRY_SDK.test(path)) {
    // The file exports this class.
    const { NodeSDK } = module.exports as { readonly NodeSDK: { readonly prototype: object } }
    Object.assign(NodeSDK.prototype, { start: noop })
  }
  // `nest new` adds this agent to every project. It would start a thread that sends its data.
  if (NEST_OBSERVE.test(path))
    Object.assign(Object(module.exports).ObserveAgentWorker.prototype, { onModuleInit: noop })
}
