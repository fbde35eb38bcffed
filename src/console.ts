/**
 * `holdfast/console`: the web console, which an application mounts behind its own login (docs/library/console.md).
 */
export {
  type ConsoleOptions,
  createConsole,
  type HoldfastConsole,
} from './console/create-console.ts'
export type { ConsoleUser } from './console/context.ts'
