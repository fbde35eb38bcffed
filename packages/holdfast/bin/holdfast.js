#!/usr/bin/env node
/**
 * Starts the published `holdfast` command, or explains that the Node version is too old.
 *
 * This file must parse on old Node versions, so it checks the version before loading anything else.
 */
const NODE_MAJOR_MIN = 24
const major = Number(process.versions.node.split('.')[0])

if (major < NODE_MAJOR_MIN) {
  console.error(
    `holdfast requires Node ${NODE_MAJOR_MIN} or later, but this is ${process.versions.node} ` +
      `(${process.execPath}).\nInstall it from https://nodejs.org, or run: npm install --save-dev node@${NODE_MAJOR_MIN}`,
  )
  process.exitCode = 3
} else {
  await import('../dist/cli/main.js')
}
