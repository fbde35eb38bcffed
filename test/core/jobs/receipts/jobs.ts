/** The program with which the tests of orphaned work run the command line. */
import { job } from 'holdfast'
import { z } from 'zod'

export const sendReceipt = job({ name: 'sendReceipt', input: z.int(), run() {} })
