import { Injectable } from '@nestjs/common'

/** The provider that the recipe in `job-worker.ts` uses. */
@Injectable()
export class Mailer {
  async send(_to: string, _idempotencyKey: string): Promise<void> {}
}
