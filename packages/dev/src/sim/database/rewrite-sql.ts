/**
 * Replaces tokens in SQL, also in the bodies of routines and the statements that they execute, but not in data.
 */
import { splitScript, tokensOf } from 'holdfast/internal'

/** Returns the replacement for one of the tokens, or `undefined` to keep it. */
export type Rewrite = (tokens: readonly string[], index: number) => string | undefined

const HAS_BODY = /^(?:do|create (?:or replace )?(?:function|procedure))\b/i

const STARTS_CODE =
  /^\s*(?:select|insert|update|delete|with|create|alter|begin|declare|(?:re)?set)\s/i

/** Returns the script with the tokens replaced. */
export function rewriteSql(script: string, rewrite: Rewrite): string {
  return splitScript(script).reduceRight(
    (whole, { start, end, text, code }) =>
      whole.slice(0, start) + rewriteCode(text, rewrite, HAS_BODY.test(code)) + whole.slice(end),
    script,
  )
}

function rewriteCode(text: string, rewrite: Rewrite, hasBody: boolean): string {
  const found = listTokens(text)
  const tokens = found.map(({ token }) => token)
  return found.reduceRight((whole, { token, offset }, index) => {
    const replacement = rewrite(tokens, index) ?? (hasBody ? rewriteBody(token, rewrite) : token)
    return whole.slice(0, offset) + replacement + whole.slice(offset + token.length)
  }, text)
}

function rewriteBody(token: string, rewrite: Rewrite): string {
  const [, tag, body] = /^(\$\w*\$)(.*)\1$/s.exec(token) ?? []
  if (body !== undefined) return `${tag}${rewriteCode(body, rewrite, true)}${tag}`
  const quoted = /^'(.*)'$/s.exec(token)?.[1]?.replaceAll("''", "'") ?? ''
  if (!STARTS_CODE.test(quoted)) return token
  return `'${rewriteCode(quoted, rewrite, true).replaceAll("'", "''")}'`
}

/** Joins the parts into which `tokensOf` splits a string with a doubled quote. */
function listTokens(text: string): readonly { token: string; offset: number }[] {
  const tokens: { token: string; offset: number }[] = []
  for (const each of tokensOf(text)) {
    const last = tokens.at(-1)
    if (last !== undefined && text.startsWith("''", each.offset - 1) && last.token.endsWith("'"))
      last.token += each.token
    else tokens.push(each)
  }
  return tokens
}
