/**
 * Reports an unsupported runtime or Node.js version clearly, before undici fails with a less helpful error.
 */
import { HoldfastError } from '../../base/errors/index.ts'

/**
 * The oldest version on which undici loads. The tested and supported versions are listed in
 * package.json.
 */
const NODE_MAJOR_MIN = 22

const { node, bun, deno, pnp } = process.versions

// Bun and Deno also report a Node version.
if (bun !== undefined || deno !== undefined) {
  const runtime = bun === undefined ? `Deno ${deno}` : `Bun ${bun}`
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `Holdfast needs Node 24 or later, but this is ${runtime}`,
    fix: 'Run the program with `node`. Install it from https://nodejs.org.',
  })
}

if (Number.parseInt(node, 10) < NODE_MAJOR_MIN) {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `Holdfast needs Node 24 or later, but the current version is ${node}`,
    fix: 'Install it from https://nodejs.org, or run: npm install --save-dev node@24',
  })
}

if (pnp !== undefined) {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: "Holdfast does not support Plug'n'Play",
    fix: 'Set `nodeLinker: node-modules` in .yarnrc.yml, and run `yarn install`.',
  })
}
