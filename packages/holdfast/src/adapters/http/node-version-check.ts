/**
 * Names a Node that is too old, before undici fails on it in words of its own.
 */
import { HoldfastError } from '../../errors/index.ts'

/** The first Node on which it loads. What is tested, and promised, stands in package.json. */
const NODE_MAJOR_MIN = 22

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `Holdfast needs Node 24 or later, and this is ${process.versions.node}`,
    fix: 'Install it from https://nodejs.org, or run: npm install --save-dev node@24',
  })
}
