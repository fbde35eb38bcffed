/** Measures how similar two names are, to recognize a misspelled one. */

/** The Levenshtein distance. */
export function editDistance(one: string, other: string): number {
  let row = Array.from({ length: other.length + 1 }, (_, index) => index)
  for (let line = 0; line < one.length; line += 1) {
    let [diagonal, left] = [line, line + 1]
    row = row.map((above, column) => {
      if (column === 0) return left
      left = Math.min(above + 1, left + 1, diagonal + Number(one[line] !== other[column - 1]))
      diagonal = above
      return left
    })
  }
  return row.at(-1) ?? 0
}
