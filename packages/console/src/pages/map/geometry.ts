/**
 * Turns the map's coordinates into CSS and SVG.
 */
import type { Box, Point } from '../../api/types.ts'

/** The style that places an element on the box. */
export function boxStyle({ x, y, width, height }: Box): Record<string, string> {
  return { left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${height}px` }
}

/** An SVG path through the points that is horizontal at each of them. */
export function linePath(points: readonly Point[]): string {
  return points
    .map(({ x, y }, index) => {
      const previous = points[index - 1]
      if (previous === undefined) return `M${x} ${y}`
      const middle = (previous.x + x) / 2
      return `C${middle} ${previous.y} ${middle} ${y} ${x} ${y}`
    })
    .join('')
}

/** An SVG path for the arrowhead at the last point. */
export function headPath(points: readonly Point[]): string {
  const [first, last] = [points[0], points.at(-1)]
  if (first === undefined || last === undefined) return ''
  return `M${last.x} ${last.y}l${last.x > first.x ? -8 : 8} -4.5v9Z`
}
