#!/usr/bin/env node
/**
 * Starts `create-holdfast`, or explains that the runtime is not supported.
 *
 * This file must parse on old Node versions, so it checks the runtime before loading anything else.
 */
const NODE_MAJOR_MIN = 26
const { node, bun, deno } = process.versions
// Bun and Deno also report a Node version.
const runtime = bun ? `Bun ${bun}` : deno ? `Deno ${deno}` : `Node.js ${node}`

if (bun || deno || Number(node.split('.')[0]) < NODE_MAJOR_MIN) {
  console.error(
    `create-holdfast needs Node.js ${NODE_MAJOR_MIN} or later, but this is ${runtime} (${process.execPath}).\n` +
      'Install it from https://nodejs.org.',
  )
  process.exitCode = 3
} else {
  const { create } = await import('../dist/create.js')
  process.exitCode = await create(process.argv.slice(2))
}
