/**
 * The words, numbers and aligned tables of all that is written about a report: a terminal and Markdown both
 * show them well.
 */
import { type Agreement, APART_MAX } from './agree.ts'
import type { Role } from './bench.ts'
import { WITHIN_MAX } from './known.ts'
import type { Report, Row } from './report.ts'

const shownAs: Readonly<Partial<Record<Role, (name: string) => string>>> = {
  holdfast: (name) => `**${name}**`,
  floor: (name) => `${name} (floor)`,
  weaker: (name) => `${name} (promises less)`,
}

/** The name, and what stands behind it if that is not a library of the same promise. */
export function shownName({ name, role }: Pick<Row, 'name' | 'role'>): string {
  return shownAs[role]?.(name) ?? name
}

/** A ratio with two digits behind the point, or two that are not nothing. */
export function ratioText(ratio: number): string {
  return ratio < 0.1 ? ratio.toPrecision(2) : ratio >= 10 ? number(ratio) : ratio.toFixed(2)
}

/** A ratio with how far it may be off; `≈` stands before what is not known well enough to be compared. */
export function sureText(text: string, share = Infinity): string {
  const off = share < Infinity ? ` ±${percent(share)}` : ''
  return share <= WITHIN_MAX ? `${text}${off}` : `≈ ${text}${off}`
}

/** A share in hundredths. */
export function percent(share: number): string {
  return `${(share * 100).toFixed(0)} %`
}

/** Digits that mean something, with thousands apart. */
export function number(value: number): string {
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2
  return value.toLocaleString('en-US', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  })
}

/** Lines as a table: the first one is its head, the first column stands to the left, all others to the right. */
export function aligned(lines: readonly (readonly string[])[]): string {
  const [first = []] = lines
  const widths = first.map((_, column) =>
    Math.max(...lines.map((line) => line[column]?.length ?? 0)),
  )
  const rule = widths.map((width, column) =>
    column === 0 ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`,
  )
  const [head = '', ...body] = lines.map((line) => joined(line, widths))
  return [head, `| ${rule.join(' | ')} |`, ...body].join('\n')
}

function joined(line: readonly string[], widths: readonly number[]): string {
  const padded = line.map((cell, column) => {
    const width = widths[column] ?? 0
    return column === 0 ? cell.padEnd(width) : cell.padStart(width)
  })
  return `| ${padded.join(' | ')} |`
}

/** How far the figures can be trusted, and who is missing. */
export function foot({ rounds, noise, missing, tookMs, agreement, at }: Report): string {
  const lines = [
    ...(at === undefined
      ? []
      : [
          `Measured at commit \`${at.commit}\` on ${at.date}${at.machine === undefined ? '' : `, on ${at.machine}`}.`,
        ]),
    `${rounds} rounds, ${(tookMs / 1_000).toFixed(0)} s in all. Between the rounds others ` +
      `used ${percent(noise.busyShare)} of ${noise.cpus} processors, and one fixed loop varied by ` +
      `±${percent(noise.loopSpread)}.`,
    ...(agreement === undefined ? [] : [agreementText(agreement)]),
    ...missing.map((each) => `Not measured: ${each}.`),
  ]
  return lines.join('\n')
}

/** How far the runs agree, and on how much of what is compared. */
export function agreementText(agreement: Agreement): string {
  const { runs, ratios, worstShare, worst, others } = agreement
  if (ratios === 0) return `${runs} runs had no ratio to agree on.`
  return (
    `${runs} runs agreed within ${percent(APART_MAX)} on ${steady(agreement)} ratios; ` +
    `they differed most, by ${percent(worstShare)}, in: ${worst}.` +
    (others === undefined
      ? ''
      : ` Of those that are shown and never compared, on ${steady(others)}.`)
  )
}

function steady({ ratios, unsteady }: Pick<Agreement, 'ratios' | 'unsteady'>): string {
  return `${ratios - unsteady.length} of ${ratios}`
}
