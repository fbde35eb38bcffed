/**
 * Builds the object that `import` sees for a module's exports.
 *
 * Node.js and the TypeScript compiler disagree about the default export of a CommonJS module, so the
 * result depends on the format of the importing file.
 */

const isObject = (value: unknown): value is object => Object(value) === value

/** As in Node.js: `default` is `module.exports`, and its properties are the named exports. */
export function toNodeNamespace(exports: unknown): object {
  const namespace = {}
  for (const key of isObject(exports) ? Object.keys(exports) : []) {
    const get = (): unknown => Reflect.get(Object(exports), key)
    if (key !== 'default') Object.defineProperty(namespace, key, { enumerable: true, get })
  }
  return Object.assign(namespace, { default: exports })
}

/**
 * As in compiled TypeScript. The namespace can be called like `module.exports`, and is its own
 * default export. A property named `default` takes precedence only without `esModuleInterop`.
 */
export function toTranspiledNamespace(exports: unknown, hasInterop: boolean): object {
  if (!isObject(exports)) return { default: exports }
  const keepsDefault = !hasInterop || Boolean(Reflect.get(exports, '__esModule'))
  if (keepsDefault && 'default' in exports) return exports
  return new Proxy(exports, {
    get: (_, key): unknown => (key === 'default' ? exports : Reflect.get(exports, key)),
  })
}

/**
 * In an import cycle, code from `tsc` reads `undefined` for an export that is not initialized yet,
 * where an ES module throws. Entities that refer to each other depend on this.
 */
export function toCyclicNamespace(module: { exports: unknown; loaded: boolean }): object {
  return new Proxy(Object(module.exports) as object, {
    get: (exports, key): unknown => {
      try {
        return Reflect.get(exports, key)
      } catch (error) {
        if (module.loaded) throw error
        return undefined
      }
    },
  })
}
