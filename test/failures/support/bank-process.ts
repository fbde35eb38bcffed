/** An instance of the bank, with the durability in `BANK_DURABILITY`. It tells its parent when it is ready. */
import { serve, system } from 'holdfast/services'
import { bankService } from '../../../examples/bank/service.ts'

const durability = process.env['BANK_DURABILITY'] === 'quorum' ? 'quorum' : 'server'
const bank = { ...bankService, db: { ...bankService.db, durability } } as const
await serve(system('banking', { services: [bank] }))
process.on('disconnect', () => process.exit()).send?.('ready')
