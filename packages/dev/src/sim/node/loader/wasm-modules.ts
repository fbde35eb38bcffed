/**
 * Lets a program import WebAssembly, by turning the import into ordinary JavaScript.
 */
import { readFileSync } from 'node:fs'

/** The part of the global that is used here. The typings of Node.js do not declare it. */
interface ModuleClass {
  new (bytes: Uint8Array): object
  imports(module: object): readonly { readonly module: string }[]
  exports(module: object): readonly { readonly name: string }[]
}

const SOURCE_IMPORT = /\bimport source ([\w$]+) from (['"][^'"\n]+\.wasm['"])/g

/** Returns the source of an ES module that instantiates a `.wasm` file, and has its exports. */
export function wrapWasmFile(path: string): string {
  const Module: ModuleClass = Reflect.get(globalThis, 'WebAssembly').Module
  const module = new Module(readFileSync(path))
  const specifiers = [...new Set(Module.imports(module).map((each) => quote(each.module)))]
  const imports = specifiers.map((specifier, index) => `${specifier}: import${index}`).join(', ')
  return [
    ...specifiers.map((specifier, index) => `import * as import${index} from ${specifier}`),
    `const instance = new WebAssembly.Instance(${compileExpression(quote(path))}, { ${imports} })`,
    ...Module.exports(module).flatMap(({ name }, index) => [
      `const export${index} = instance.exports[${quote(name)}]`,
      `export { export${index} as ${quote(name)} }`,
    ]),
  ].join('\n')
}

/** Replaces each `import source`, which SWC would treat as an import of the instance. It keeps line numbers. */
export function replaceSourceImports(source: string): string {
  return source.replaceAll(
    SOURCE_IMPORT,
    (_, name: string, specifier: string) =>
      `const ${name} = ${compileExpression(`new URL(import.meta.resolve(${specifier}))`)};`,
  )
}

function compileExpression(path: string): string {
  return `new WebAssembly.Module(process.getBuiltinModule('node:fs').readFileSync(${path}))`
}

function quote(text: string): string {
  return JSON.stringify(text)
}
