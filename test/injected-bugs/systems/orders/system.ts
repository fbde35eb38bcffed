/**
 * The correct checkout workflow of the simulator's tests, for bugs in the workflow engine.
 */
import { createCheckout } from '../../../dev/sim/checkout/system.ts'

export const checkout = createCheckout()
