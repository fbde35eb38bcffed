/** A ledger on NestJS, written as the Nest CLI would compile it. */
import { Body, Controller, Headers, Module, Post } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { LedgerService } from '@app/ledger.service'

@Controller('charges')
class ChargesController {
  constructor(private readonly ledger: LedgerService) {}

  @Post()
  async create(@Body('order') order: number, @Headers('idempotency-key') key: string) {
    await this.ledger.charge(order, key)
    return { charged: true }
  }
}

@Module({ controllers: [ChargesController], providers: [LedgerService] })
class AppModule {}

async function bootstrap(): Promise<void> {
  const app = await NestFactory.create(AppModule)
  app.enableShutdownHooks()
  await app.listen(3000)
}

void bootstrap()
