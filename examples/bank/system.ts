/**
 * A system with one service: the smallest example in which concurrent requests can conflict.
 */
import { system } from 'holdfast/services'
import { bankService } from './service.ts'

export const banking = system('banking', { services: [bankService] })
