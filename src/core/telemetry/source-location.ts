/**
 * Finds the location in the user's code, such as `orders/app.ts:12`, from a stack trace.
 *
 * A location has only the last two path segments. That is enough to find the file and is the same
 * on every machine, which matters because locations appear in the simulator's trace, and the trace
 * is hashed.
 */
import { sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { MODULE_ROOT } from '../base/modules/module-root.ts'

/** The folders of Holdfast's packages, as they are written in stack frames. */
const frameworkFolders = new Set<string>()

addFrameworkFolder(MODULE_ROOT)

/**
 * Marks a folder as part of Holdfast, so that its stack frames are not reported as the user's code.
 */
export function addFrameworkFolder(path: string): void {
  // A frame of a CommonJS module has a path, and a frame of an ES module has a URL.
  frameworkFolders.add(path + sep).add(pathToFileURL(path + sep).pathname)
}

/**
 * Matches `at f (file:///srv/app.ts?holdfast=3:12:5)`, `at /srv/app.cjs:12:5`, and the first line
 * of a syntax error, `file:///srv/app.ts:12`. It does not match a message that ends like a path,
 * such as `no page at /users:1`.
 */
const FRAME = /^(?:at (?:.*?[ (])??)?(file:\/\/)?(\/[^()]+?)(?:\?[^:]*)?:(\d+)(?::\d+)?\)?$/

/**
 * Returns the location of the first stack frame in the user's code, or else of the first frame in a
 * third-party package.
 */
export function findUserLocation(stack: string | undefined): string | undefined {
  const frames = (stack ?? '').split('\n').flatMap(parseFrame)
  return (frames.find(({ path }) => !path.includes('/node_modules/')) ?? frames[0])?.location
}

/** Returns true if a stack frame is in Holdfast's own code. */
export function isFrameworkFrame(line: string): boolean {
  return [...frameworkFolders].some((folder) => line.includes(folder)) && !line.includes('.test.ts')
}

interface Frame {
  readonly path: string
  readonly location: string
}

function parseFrame(line: string): readonly Frame[] {
  const [, scheme, file, lineNumber] = FRAME.exec(line.trim()) ?? []
  if (file === undefined || isFrameworkFrame(file)) return []
  // Only URLs are percent-encoded. In a plain path, `100%` can be a directory name.
  const path = scheme === undefined ? file : decodePath(file)
  return [{ path, location: `${path.split('/').slice(-2).join('/')}:${lineNumber}` }]
}

/**
 * Returns a malformed path unchanged, because throwing would hide the error that is being reported.
 */
function decodePath(file: string): string {
  try {
    return decodeURIComponent(file)
  } catch {
    return file
  }
}
