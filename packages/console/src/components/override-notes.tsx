/**
 * Names the overrides of one kind of work, on the page where an operator would wonder why it waits.
 */
import type { Override, OverrideTarget } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { pageUrl } from '../router.ts'

/** Returns the overrides in force whose targets have one of these kinds. */
export function useOverrides(...kinds: OverrideTarget['kind'][]): readonly Override[] {
  const { overrides = [], targets = [] } = useQuery('GET /api/overrides', {}).data ?? {}
  const names = new Set(targets.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name))
  return overrides.filter(({ target }) => names.has(target))
}

/** It renders nothing while there are none. */
export function OverrideNotes({ kind }: { kind: OverrideTarget['kind'] }) {
  return (
    <>
      {useOverrides(kind).map(({ id, subject, limits, actor, reason }) => (
        <p key={id} class="text-fault">
          <a class="mono" href={pageUrl('overrides')}>
            {subject}
          </a>
          : <strong>{limits}</strong>, by {actor}: {reason}
        </p>
      ))}
    </>
  )
}
