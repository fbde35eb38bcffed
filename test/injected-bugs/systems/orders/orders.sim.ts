/**
 * Each order must end with all of its bookings or with none.
 */
export { scenario } from '../../../dev/sim/checkout/system.ts'
