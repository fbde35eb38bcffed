/**
 * Refuses a Node.js that is too old. The build makes the entry points load this module before any other, which could fail
 * with a less helpful error. For the same reason, it imports nothing.
 */
const NODE_MAJOR_MIN = 22

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN)
  throw new Error(
    `Holdfast needs Node.js ${NODE_MAJOR_MIN} or later, but this is ${process.versions.node}. Install it from https://nodejs.org.`,
  )
