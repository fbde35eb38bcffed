/**
 * The badges for the HTTP status and the business error of a trace or a span.
 */
import type { Span, TraceSummary } from '../../api/types.ts'
import { Badge } from '../../components/badge.tsx'

type OutcomeProps = Pick<TraceSummary, 'statusCode' | 'refusal'>

/** Reads the outcome from a span's attributes. */
export function outcomeOf({ attributes }: Span): OutcomeProps {
  const { 'http.response.status_code': status, 'holdfast.refusal': refusal } = attributes
  return {
    statusCode: typeof status === 'number' ? status : null,
    refusal: typeof refusal === 'string' ? refusal : null,
  }
}

/** True if `Outcome` shows anything. */
export function hasOutcome({ statusCode, refusal }: OutcomeProps): boolean {
  return statusCode !== null || refusal !== null
}

/** Such as `409` and `declined`. */
export function Outcome({ statusCode, refusal }: OutcomeProps) {
  return (
    <>
      {statusCode !== null && (
        <Badge tone={statusCode < 400 ? 'good' : statusCode < 500 ? 'warn' : 'bad'}>
          {statusCode}
        </Badge>
      )}
      {refusal !== null && <Badge tone="warn">{refusal}</Badge>}
    </>
  )
}
