/**
 * Finds the location in the user's code at which something was declared.
 */

/**
 * Matches a stack frame and captures its file and line, such as `file:///shop/edges.ts` and `12`.
 */
const FRAME = /(?:\(|at (?:async )?)((?:file:\/\/)?(?:\/|[A-Za-z]:[\\/])[^()]*):(\d+):\d+\)?$/

/**
 * Returns the file and line of the first stack frame outside Holdfast, or `undefined` if the stack
 * has none. The top frame is this function's own, which is in `src/core/model` or in `dist/chunks`. Everything
 * under `src` or `dist` belongs to Holdfast.
 */
export function findCallerLocation(
  stack: unknown = new Error('stack capture').stack,
): string | undefined {
  if (typeof stack !== 'string') return undefined
  const [ownFrame, ...frames] = stack.split('\n').flatMap((line) => {
    const [, file, number] = FRAME.exec(line) ?? []
    return file === undefined ? [] : [{ file, location: `${file}:${number}` }]
  })
  const packageRoot = ownFrame?.file.replace(/(?:core[/\\]model|[^/\\]+)[/\\][^/\\]+$/, '')
  return frames.find(({ file }) => packageRoot !== undefined && !file.startsWith(packageRoot))
    ?.location
}
