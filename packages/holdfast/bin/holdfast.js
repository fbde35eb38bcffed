#!/usr/bin/env node
/**
 * Starts the published `holdfast` command, or explains that the runtime is not supported.
 *
 * This file must parse on old Node versions, so it checks the runtime before loading anything else.
 */
const NODE_MAJOR_MIN = 24
const { node, bun, deno, pnp } = process.versions
// Bun and Deno also report a Node version.
const runtime = bun ? `Bun ${bun}` : deno ? `Deno ${deno}` : node

if (bun || deno || Number(node.split('.')[0]) < NODE_MAJOR_MIN) {
  console.error(
    `holdfast requires Node ${NODE_MAJOR_MIN} or later, but this is ${runtime} ` +
      `(${process.execPath}).\nInstall it from https://nodejs.org, or run: npm install --save-dev node@${NODE_MAJOR_MIN}`,
  )
  process.exitCode = 3
} else if (pnp) {
  console.error(
    "holdfast does not support Plug'n'Play.\nSet `nodeLinker: node-modules` in .yarnrc.yml, and run `yarn install`.",
  )
  process.exitCode = 3
} else {
  await import('../dist/cli/main.js')
}
