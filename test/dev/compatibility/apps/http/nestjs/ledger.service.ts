/** The provider that the controller receives by its type. */
import { Injectable } from '@nestjs/common'
import { charge } from '../ledger'

@Injectable()
export class LedgerService {
  async charge(order: number, key: string): Promise<void> {
    await charge(order, key)
  }
}
