/**
 * Says why a job or a run waits, and links to the page on which that can be changed.
 */
import type { JobDetails, WaitReason } from '../../api/types.ts'
import { Badge, type Tone } from '../../components/badge.tsx'
import { Card } from '../../components/page.tsx'
import { TextWithCode } from '../../components/values.tsx'
import { pageUrl } from '../../router.ts'
import { Moment, workUrl } from './links.tsx'

/** `until` introduces the time of a reason. */
const KINDS: Record<WaitReason['kind'], { label: string; tone?: Tone; until?: string }> = {
  delay: { label: 'Delay' },
  limit: { label: 'Limit', tone: 'warn', until: 'There is room again' },
  breaker: { label: 'Breaker', tone: 'bad', until: 'It lets one attempt through' },
  pause: { label: 'Pause', tone: 'warn', until: 'The pause ends' },
  'earlier-item': { label: 'Earlier item' },
  'no-worker': { label: 'No worker', tone: 'bad' },
  operator: { label: 'Parked', tone: 'bad', until: 'A worker looks at it again' },
  event: { label: 'Event', until: 'It times out' },
  children: { label: 'Children' },
  parent: { label: 'Parent' },
  turn: { label: 'Its turn' },
}

/** It renders nothing for work that is running or has ended. */
export function WaitReasons({
  work,
}: {
  work: Pick<JobDetails, 'service' | 'name' | 'tenant' | 'waitsFor'>
}) {
  if (work.waitsFor.length === 0) return null
  return (
    <Card title="Why it waits" class="wait-reasons">
      <ul class="list">
        {work.waitsFor.map(({ kind, text, untilMs, jobId }) => {
          const { label, tone = 'info', until = 'It is due' } = KINDS[kind]
          return (
            <li key={text}>
              <Badge tone={tone}>{label}</Badge>
              <p>
                <TextWithCode text={text} />{' '}
                {untilMs !== undefined && (
                  <>
                    {until} <Moment atMs={untilMs} />.{' '}
                  </>
                )}
                {jobId !== undefined && <a href={workUrl({ ...work, id: jobId })}>Open that job</a>}
                {kind === 'pause' && <a href={pageUrl('overrides')}>Open the overrides</a>}
                {kind === 'no-worker' && <a href={pageUrl('overview')}>See the live workers</a>}
              </p>
            </li>
          )
        })}
      </ul>
    </Card>
  )
}
