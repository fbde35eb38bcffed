/**
 * Lets Holdfast run inside an ES module that esbuild has bundled. The build makes the entry points load this module.
 *
 * esbuild turns each `require` of a Node.js module into a call of the global `require`, which an ES module lacks. That
 * also affects `pg` and `pino`, so Holdfast cannot avoid it by changing its own imports.
 */
try {
  // oxlint-disable-next-line import/no-unassigned-import -- The call only tests `require`.
  require('node:module')
} catch {
  const { createRequire } = process.getBuiltinModule('node:module')
  globalThis.require = createRequire(import.meta.filename)
}
