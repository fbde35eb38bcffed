/**
 * Refuses a Node.js that is too old. The build makes the entry points load this module before any other, which could fail
 * with a less helpful error. For the same reason, it imports nothing.
 */
const NODE_MAJOR_MIN = 26
const { node, bun } = process.versions

if (Number.parseInt(node, 10) < NODE_MAJOR_MIN)
  throw new Error(
    bun === undefined
      ? `Holdfast needs Node.js ${NODE_MAJOR_MIN} or later, but this is ${node}. Install it from https://nodejs.org.`
      : `Holdfast needs the features of Node.js ${NODE_MAJOR_MIN}, which Bun ${bun} lacks. Run \`bun upgrade\`.`,
  )
