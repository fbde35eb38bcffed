/**
 * The text form of a set of buckets, such as `0-127,300`.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'

/** Formats buckets as ascending ranges. */
export function formatBuckets(buckets: readonly number[]): string {
  const ranges: [first: number, last: number][] = []
  for (const bucket of buckets.toSorted((a, b) => a - b)) {
    const range = ranges.at(-1)
    if (range?.[1] === bucket - 1) range[1] = bucket
    else ranges.push([bucket, bucket])
  }
  return ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(',')
}

/** Returns the buckets in ascending order. @throws HF_USAGE (effect none) */
export function parseBuckets(text: string, bucketCount: number): number[] {
  const buckets = new Set<number>()
  for (const range of text.split(',')) {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range.trim()) ?? []
    if (!(Number(first) <= Number(last) && Number(last) < bucketCount)) {
      throw new HoldfastError('HF_USAGE', {
        detail: `'${range.slice(0, 40)}' is not a bucket or a range of buckets from 0 to ${bucketCount - 1}`,
        fix: 'Write buckets like 17 or 0-7,12. To move the bucket of a key, use `holdfast shards isolate <key>`.',
      })
    }
    for (let bucket = Number(first); bucket <= Number(last); bucket += 1) buckets.add(bucket)
  }
  return [...buckets].toSorted((a, b) => a - b)
}
