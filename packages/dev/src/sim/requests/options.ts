/**
 * The options of a generated workload.
 */
import type { WorkloadContext } from '../cluster/workload.ts'
import type { GeneratedUser } from './session.ts'

/**
 * Adjusts the requests that the simulator generates for a scenario without a `workload`. An invalid
 * option or file is rejected with HF_CONFIG_INVALID.
 *
 * @example
 * const generate: GenerateOptions = { fields: { coupon: (random) => random.pick(['TEN', 'FREE']) } }
 */
export interface GenerateOptions {
  /** The operations that get no generated request, such as a long poll. They have the names that the summary shows. */
  readonly skip?: readonly string[]
  /**
   * Runs at the start of every run, without faults. It can return users by name, who replace the
   * generated ones. The user named `stranger` only repeats the requests of others, in the access check.
   *
   * @defaultValue none
   */
  readonly setup?: (
    world: WorkloadContext,
  ) => Promise<Readonly<Record<string, GeneratedUser>> | void>
  /**
   * Functions that return the JSON value of a field, by its name (`sku`) or by operation and name
   * (`orders.place.sku`).
   *
   * @defaultValue none
   */
  readonly fields?: Readonly<Record<string, (random: WorkloadContext['random']) => unknown>>
  /**
   * Files from `holdfast sim record`. Each exploration starts with the requests of the next one.
   *
   * @defaultValue in `holdfast sim`, the `*.recording.json` files in the project's folder
   */
  readonly recordings?: readonly URL[]
  /**
   * A file with traces, in OTLP JSON or from the console. Each seed ends with their requests and faults.
   *
   * @defaultValue the file of `--from-trace`
   */
  readonly trace?: URL
}
