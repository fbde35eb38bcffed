/**
 * Where in the user's code something happened, as `orders/app.ts:12`.
 *
 * The two last parts of the path are enough for a reader and the same on every machine, which matters
 * because places stand in the trace, and the trace is hashed.
 */

/** The source folders of Holdfast's packages, URL-encoded as in a stack frame. */
const frameworkFolders = [new URL('..', import.meta.url).pathname]

/** Marks a folder as part of Holdfast, so that its stack frames are not reported as the user's code. */
export function addFrameworkFolder(folder: URL): void {
  frameworkFolders.push(folder.pathname)
}

/**
 * `at f (file:///srv/app.ts?holdfast=3:12:5)`, `at /srv/app.cjs:12:5`, and the first line of a file
 * that cannot be parsed, `file:///srv/app.ts:12`. A message may end like one: `no page at /users:1`.
 */
const FRAME = /^(?:at (?:.*?[ (])??)?(file:\/\/)?(\/[^()]+?)(?:\?[^:]*)?:(\d+)(?::\d+)?\)?$/

/** The first line of a stack that is the user's; one in a package, if there is no other. */
export function placeOf(stack: string | undefined): string | undefined {
  const frames = (stack ?? '').split('\n').flatMap(framesOf)
  return (frames.find(({ path }) => !path.includes('/node_modules/')) ?? frames[0])?.place
}

/** True for a line of a stack that lies in Holdfast itself. */
export function isOwn(line: string): boolean {
  return frameworkFolders.some((folder) => line.includes(folder)) && !line.includes('.test.ts')
}

interface Frame {
  readonly path: string
  readonly place: string
}

function framesOf(line: string): readonly Frame[] {
  const [, scheme, file, row] = FRAME.exec(line.trim()) ?? []
  if (file === undefined || isOwn(file)) return []
  // Only what has a scheme is encoded: `100%` may be the name of a folder.
  const path = scheme === undefined ? file : decoded(file)
  return [{ path, place: `${path.split('/').slice(-2).join('/')}:${row}` }]
}

/** As it is, if it is not encoded: whoever looks for a place has an error already. */
function decoded(file: string): string {
  try {
    return decodeURIComponent(file)
  } catch {
    return file
  }
}
