#!/usr/bin/env node
/**
 * Starts the published `holdfast` command, or explains that this Node.js is too old.
 */
import('../dist/core/base/modules/node-version-check.js').then(
  () => import('../dist/cli/main.js'),
  (error) => {
    console.error(error.message)
    process.exitCode = 3
  },
)
