/**
 * Names the overrides of one kind of work, on the page where an operator would wonder why it waits.
 */
import type { OverrideTarget } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { pageUrl } from '../router.ts'

/** It renders nothing while there are none. */
export function OverrideNotes({ kind }: { kind: OverrideTarget['kind'] }) {
  const { overrides = [], targets = [] } = useQuery('GET /api/overrides', {}).data ?? {}
  const names = new Set(targets.filter((each) => each.kind === kind).map(({ name }) => name))
  return (
    <>
      {overrides
        .filter(({ target }) => names.has(target))
        .map(({ id, subject, limits, actor, reason }) => (
          <p key={id} class="text-fault">
            <a class="mono" href={pageUrl('overrides')}>
              {subject}
            </a>
            : <strong>{limits}</strong> by {actor} ({reason})
          </p>
        ))}
    </>
  )
}
