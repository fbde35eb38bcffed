/** Runs `ledger` in a process of its own, until SIGTERM or the end of its parent. */
import { serve } from 'holdfast/services'
import { declareShop } from './system.ts'

process.once('disconnect', () => process.exit(1))
const running = await serve(declareShop(process.env['SHOP'] ?? '', { isLooped: true }).shop)
process.once('SIGTERM', () => void running.drain().then(() => process.exit(0)))
process.send?.('ready')
