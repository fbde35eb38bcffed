/**
 * Names the overrides of one kind of work, on the page where an operator would wonder why it waits.
 */
import type { Override, OverrideTarget } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { pageUrl } from '../router.ts'

/** Returns the overrides in force whose targets have this kind. */
export function useOverrides(kind: OverrideTarget['kind']): readonly Override[] {
  const { overrides = [], targets = [] } = useQuery('GET /api/overrides', {}).data ?? {}
  const names = new Set(targets.filter((each) => each.kind === kind).map(({ name }) => name))
  return overrides.filter(({ target }) => names.has(target))
}

/** It renders nothing while there are none. A workflow is a job whose target is named `service:NAME`. */
export function OverrideNotes({
  kind,
  ofWorkflows = false,
}: {
  kind: OverrideTarget['kind']
  ofWorkflows?: boolean
}) {
  const overrides = useOverrides(kind).filter(
    ({ target }) => /^[\w-]+:/.test(target) === ofWorkflows,
  )
  return (
    <>
      {overrides.map(({ id, subject, limits, actor, reason }) => (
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
