/**
 * Lists and replaces the scalars in a JSON value.
 */
import { isObject } from '../../../map/index.ts'

/** The keys and indexes that lead to a part of a JSON value. */
export type Path = readonly string[]

/** Copies a JSON value, and replaces everything in it that is not an object or an array. */
export function mapLeaves(
  value: unknown,
  replace: (leaf: unknown, path: Path) => unknown,
  path: Path = [],
): unknown {
  if (Array.isArray(value))
    return value.map((each, index) => mapLeaves(each, replace, [...path, String(index)]))
  if (!isObject(value)) return replace(value, path)
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, mapLeaves(each, replace, [...path, name])]),
  )
}

/** Lists the strings and numbers in a JSON value. */
export function listLeaves(value: unknown): readonly (readonly [Path, string | number])[] {
  const leaves: (readonly [Path, string | number])[] = []
  mapLeaves(value, (leaf, path) => {
    if (typeof leaf === 'string' || typeof leaf === 'number') leaves.push([path, leaf])
  })
  return leaves
}

/** Returns the last part of a path that is not an index. */
export function fieldOf(path: Path): string {
  return path.findLast((part) => !/^\d+$/.test(part)) ?? ''
}
