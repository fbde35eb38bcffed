/**
 * The words of a benchmark: subjects that are measured, measures that are taken of each.
 *
 * Intuition: a subject is opened once, works for a short window in every turn between its rivals, and is closed.
 * One window gives several measures, so that throughput and CPU tell of the same moment.
 */

/**
 * What a subject stands for. `floor`: what the machine allows, written by hand without a library.
 * `peer`: a library that a user would choose instead. `weaker`: one that promises less, so that it is shown
 * and never the best peer. `variant`: Holdfast in another setting.
 */
export type Role = 'floor' | 'peer' | 'weaker' | 'holdfast' | 'variant'

/** One number for each measure, by its name. */
export type Sample = Readonly<Record<string, number>>

/** A subject that is ready to be measured. */
export interface Opened {
  /** One window. Turns count from 0 in each round, and a measure need not be taken in all of them. */
  sample(turn: number): Promise<Sample>
  close(): Promise<void>
}

/** What is measured beside the others. */
export interface Subject {
  readonly name: string
  readonly role: Role
  /** How much there is of what grows, where that is the question. */
  readonly size?: number
  /** Rejects where the subject is not installed; the run then goes on without it. */
  open(): Promise<Opened>
}

/** One column of the result. */
export interface Measure {
  /** The key of its numbers in a sample. */
  readonly name: string
  readonly unit: string
  readonly better: 'less' | 'more'
  /**
   * Which window stands for its round: the middle one, or the best, where whatever disturbs can only make one worse.
   * @defaultValue 'middle'
   */
  readonly counts?: 'middle' | 'best'
  /** False for what a shared machine moves, as the wall clock: shown, never a regression. */
  readonly isCompared: boolean
  /** The heading of its column on the page. Who has none stands in the file of the result alone. */
  readonly column?: string
}

/** One question, and everybody who answers it. */
export interface Bench {
  readonly name: string
  /** What one sample does, as the report says it. */
  readonly question: string
  /** The first one is the headline. */
  readonly measures: readonly [Measure, ...Measure[]]
  /**
   * In the order of their windows. The floor and the best peer belong in the middle, near everybody: what disturbs them
   * is in every ratio, and at an end of the list two windows follow each other and are disturbed together.
   */
  readonly subjects: readonly Subject[]
  /**
   * True if no round must go before that is thrown away: because opening warms a subject up, or because every
   * sample has processes of its own.
   */
  readonly isWarm?: boolean
  /** How many windows of each subject a round has. @defaultValue 1 */
  readonly turns?: number
  /** The least number of rounds. @defaultValue 6 */
  readonly rounds?: number
  /** No further round begins after so long, whatever is not known well enough by then. @defaultValue 120,000 */
  readonly msMax?: number
  /** Frees what the subjects have in common, such as a database server. Several runs share it; each opens the subjects anew. */
  close?(): Promise<void>
}
