/**
 * Splits the text of a function into tokens, nested by their brackets. It drops comments and formatting.
 *
 * This is no parser of JavaScript. It never throws, and its callers treat what they do not recognize as unknown. A
 * parser from npm was rejected, because every worker would load it to learn a few facts about short functions.
 */

/** A word, a literal, an operator, or a pair of brackets. */
export interface Token {
  readonly kind: 'word' | 'number' | 'string' | 'template' | 'regexp' | 'operator' | '(' | '[' | '{'
  /** The source of the token. That of a string has no quotes, and that of a template has `${}` for each expression. */
  readonly text: string
  /** The tokens between the brackets. A template has one `{` for each expression. */
  readonly inner: readonly Token[]
  /** True if a line break precedes it. */
  readonly startsLine: boolean
}

const SPACE = /(?:\s+|\/\/.*|\/\*[^]*?\*\/)*/y
const TEMPLATE_TEXT = /(?:\\[^]|\$(?!\{)|[^\\`$])*/y
const REGEXP = /\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[])+\/\w*/y
const PATTERNS = [
  ['word', /[\p{ID_Start}$_#][\p{ID_Continue}$]*/uy],
  ['number', /\.?\d(?:[eE][+-]|[\w.])*/y],
  ['string', /'(?:\\[^]|[^\\'])*'|"(?:\\[^]|[^\\"])*"/y],
  [
    'operator',
    /=>|\.\.\.|\?\.(?!\d)|\+\+|--|[=!]==?|(?:\?\?|&&|\|\||\*\*|<<|>>>?|[-+*/%&|^<>])=?|[^]/y,
  ],
] as const

/** The keywords that an operand follows. */
const PREFIX_WORDS = new Set(
  'await case const delete else in instanceof let new of return throw typeof var void yield'.split(
    ' ',
  ),
)

/** Returns the tokens of a function's text. */
export function tokenize(source: string): readonly Token[] {
  return new Scanner(source).readGroup()
}

/** True if the token is one of these words or operators. */
export function is(token: Token | undefined, ...texts: readonly string[]): boolean {
  return (token?.kind === 'word' || token?.kind === 'operator') && texts.includes(token.text)
}

/** True if an expression can end with the token. */
export function endsOperand(token: Token | undefined): boolean {
  if (token === undefined || token.kind === 'operator') return is(token, '++', '--')
  return token.kind !== 'word' || !PREFIX_WORDS.has(token.text)
}

/** Splits a list at its commas. */
export function splitAtCommas(tokens: readonly Token[]): Token[][] {
  const parts: Token[][] = [[]]
  for (const token of tokens) {
    if (is(token, ',')) parts.push([])
    else parts.at(-1)?.push(token)
  }
  return parts.filter((part) => part.length > 0)
}

/** Returns the tokens from `start` to one of the `separators`, or to the end of a statement without a semicolon. */
export function readExpression(
  tokens: readonly Token[],
  start: number,
  ...separators: readonly string[]
): readonly Token[] {
  const endsBefore = (token: Token, at: number): boolean =>
    is(token, ';', ...separators) ||
    (at > start && token.startsLine && token.kind === 'word' && endsOperand(tokens[at - 1]))
  const end = tokens.findIndex((token, at) => at >= start && endsBefore(token, at))
  return tokens.slice(start, end < 0 ? undefined : end)
}

/** Returns the lists of tokens at every depth. */
export function listGroups(tokens: readonly Token[]): (readonly Token[])[] {
  return [tokens, ...tokens.flatMap(({ inner }) => (inner.length > 0 ? listGroups(inner) : []))]
}

/** A function within a list of tokens. */
export interface FunctionSyntax {
  readonly parameters: readonly Token[]
  /** The statements, or the expression of an arrow function without braces. */
  readonly body: readonly Token[]
  readonly hasBraces: boolean
  /** The index after its last token. */
  readonly end: number
}

/** Returns the function whose parameters are at the index, if there is one. */
export function functionAt(tokens: readonly Token[], at: number): FunctionSyntax | undefined {
  const [token, next, block] = tokens.slice(at, at + 3)
  if (token === undefined) return undefined
  const parameters = token.kind === '(' ? token.inner : [token]
  if (is(next, '=>')) {
    if (block?.kind === '{') return { parameters, body: block.inner, hasBraces: true, end: at + 3 }
    const body = readExpression(tokens, at + 2, ',')
    return { parameters, body, hasBraces: false, end: at + 2 + body.length }
  }
  const isStatement = is(tokens[at - 1], 'if', 'for', 'await', 'while', 'switch', 'catch')
  if (token.kind !== '(' || next?.kind !== '{' || isStatement) return undefined
  return { parameters, body: next.inner, hasBraces: true, end: at + 2 }
}

/** Returns the parts of the function that the tokens are. */
export function outermostFunction(tokens: readonly Token[]): FunctionSyntax | undefined {
  return tokens
    .keys()
    .map((at) => functionAt(tokens, at))
    .find((each) => each !== undefined)
}

class Scanner {
  readonly #source: string
  #at = 0

  constructor(source: string) {
    this.#source = source
  }

  /** Reads the tokens up to a closing bracket, and that bracket. */
  readGroup(): Token[] {
    const tokens: Token[] = []
    for (;;) {
      const startsLine = this.#read(SPACE).includes('\n')
      const first = this.#source[this.#at]
      if (first === undefined || ')]}'.includes(first)) break
      tokens.push({ inner: [], startsLine, ...this.#readToken(first, tokens.at(-1)) })
    }
    this.#at += 1
    return tokens
  }

  #readToken(
    first: string,
    previous: Token | undefined,
  ): Pick<Token, 'kind' | 'text'> & Partial<Token> {
    if (first === '(' || first === '[' || first === '{') {
      this.#at += 1
      return { kind: first, text: '', inner: this.readGroup() }
    }
    if (first === '`') return this.#readTemplate()
    const regexp = first === '/' && !endsOperand(previous) ? this.#read(REGEXP) : ''
    if (regexp !== '') return { kind: 'regexp', text: regexp }
    for (const [kind, pattern] of PATTERNS) {
      const text = this.#read(pattern)
      if (text !== '') return { kind, text: kind === 'string' ? text.slice(1, -1) : text }
    }
    return { kind: 'operator', text: '' }
  }

  #readTemplate(): Omit<Token, 'startsLine'> {
    const inner: Token[] = []
    this.#at += 1
    let text = this.#read(TEMPLATE_TEXT)
    while (this.#source.startsWith('${', this.#at)) {
      this.#at += 2
      inner.push({ kind: '{', text: '', inner: this.readGroup(), startsLine: false })
      text += '${}' + this.#read(TEMPLATE_TEXT)
    }
    this.#at += 1
    return { kind: 'template', text, inner }
  }

  /** Consumes and returns the match at the current position, which is empty if there is none. */
  #read(pattern: RegExp): string {
    pattern.lastIndex = this.#at
    const text = pattern.exec(this.#source)?.[0] ?? ''
    this.#at += text.length
    return text
  }
}
