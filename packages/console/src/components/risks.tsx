/**
 * The fields with which an operator accepts the risks of a retry. The server finds them.
 */
import { TextWithCode } from './values.tsx'

/** Each text continues the sentence "Also include work that…". */
const RISKS: Readonly<Record<string, string>> = {
  duplicate: 'may have taken effect already, and could do so twice',
  compensated: 'was undone, and then takes effect after all',
  handled: 'the application has already treated as failed, or whose results it has used',
  canceled: 'was canceled or aborted',
}

/** The names that `--allow` takes. */
export const RISK_NAMES = Object.keys(RISKS)

/** The form cannot be submitted until each risk of one job or run is checked. */
export function ConfirmRisks(props: {
  noun: string
  risks: readonly { readonly risk: string; readonly problem: string }[]
}) {
  return (
    <>
      {props.risks.map(({ risk, problem }) => (
        <label key={problem} class="choice notice warn">
          <input type="checkbox" required />
          <span>
            Continue although the {props.noun} <TextWithCode text={problem} /> (<code>{risk}</code>
            ).
          </span>
        </label>
      ))}
    </>
  )
}

/** Lets an operator include work that a retry would otherwise leave out. */
export function AllowRisks(props: {
  offered: readonly string[]
  allow: readonly string[]
  onChange: (allow: readonly string[]) => void
}) {
  const { offered, allow, onChange } = props
  const shown = RISK_NAMES.filter((each) => offered.includes(each) || allow.includes(each))
  const toggle = (risk: string) =>
    onChange(RISK_NAMES.filter((each) => allow.includes(each) !== (each === risk)))
  if (shown.length === 0) return null
  return (
    <fieldset class="choices risks">
      <legend class="muted">I have checked what has happened. Also include work that…</legend>
      {shown.map((risk) => (
        <label key={risk} class="choice">
          <input type="checkbox" checked={allow.includes(risk)} onChange={() => toggle(risk)} />
          <span>
            {RISKS[risk]} (<code>{risk}</code>)
          </span>
        </label>
      ))}
    </fieldset>
  )
}
