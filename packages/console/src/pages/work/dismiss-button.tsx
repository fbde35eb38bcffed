/**
 * Dismisses the failure of one job or run.
 */
import { request } from '../../api/client.ts'
import type { JobDetails } from '../../api/types.ts'
import { ConfirmButton } from '../../components/action-button.tsx'
import { Badge } from '../../components/badge.tsx'

type Work = Pick<JobDetails, 'service' | 'name' | 'id' | 'tenant' | 'canDismiss' | 'isDismissed'>

/** The name of a run begins with `workflow:`. A failure that was dismissed has a badge instead of the button. */
export function DismissButton({ work }: { work: Work }) {
  const { service, name, id, tenant, canDismiss, isDismissed } = work
  if (isDismissed) return <Badge tone="neutral">Failure dismissed</Badge>
  if (!canDismiss) return null
  const target = { service, name, id, tenant: tenant || undefined }
  return (
    <ConfirmButton
      label="Dismiss"
      title="Dismiss the failure"
      isReasonRequired
      send={(reason) => request('POST /api/failure/dismiss', { ...target, reason })}
    >
      The failure no longer counts as a problem, and raises no alert. The work's retention begins
      now, and you can retry it until that ends. If it fails again, it counts again.
    </ConfirmButton>
  )
}
