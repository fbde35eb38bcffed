/** The entry point of the image. */
import { serve } from 'holdfast/services'
import { shop } from './system.ts'

const running = await serve(shop)
process.once('SIGTERM', () => void running.drain())
