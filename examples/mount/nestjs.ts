/**
 * The shop in NestJS. Node.js cannot run decorators without a compiler, so this file calls them as
 * functions. docs/library/nestjs.md shows the usual form.
 */
/* oxlint-disable no-extraneous-class -- NestJS identifies a module by its class. */
import type { IncomingMessage } from 'node:http'
import {
  Body,
  Controller,
  Get,
  HttpCode,
  Inject,
  Module,
  Post,
  ServiceUnavailableException,
} from '@nestjs/common'
import { type AbstractHttpAdapter, NestFactory } from '@nestjs/core'
import { HoldfastModule, HoldfastService } from 'holdfast/nestjs'
import { type Application, findUser, portOf, Prices, type Settings } from './application.ts'
import { createShop } from './system.ts'

class AppController {
  readonly #holdfast: HoldfastService

  constructor(holdfast: HoldfastService) {
    this.#holdfast = holdfast
  }

  echo(body: unknown): unknown {
    return body
  }

  async ready(): Promise<void> {
    if ((await this.#holdfast.mounted?.isReady()) !== true) throw new ServiceUnavailableException()
  }
}
Controller()(AppController)
Inject(HoldfastService)(AppController, undefined, 0)
Body()(AppController.prototype, 'echo', 0)
Reflect.decorate([Post('echo'), HttpCode(200)], AppController.prototype, 'echo', {
  value: Reflect.get(AppController.prototype, 'echo'),
})
Reflect.decorate([Get('ready')], AppController.prototype, 'ready', {
  value: Reflect.get(AppController.prototype, 'ready'),
})

export async function startNest(
  { port, prices, environment }: Settings,
  platform: AbstractHttpAdapter,
): Promise<Application> {
  class PricesModule {}
  Module({ providers: [{ provide: Prices, useValue: prices }], exports: [Prices] })(PricesModule)

  const holdfast = HoldfastModule.forRootAsync({
    imports: [PricesModule],
    inject: [Prices],
    useFactory: (injected: Prices) => ({
      system: createShop(injected),
      environment,
      user: ({ headers }: Pick<IncomingMessage, 'headers'>) => findUser(headers.cookie),
    }),
  })
  class AppModule {}
  Module({ imports: [PricesModule, holdfast], controllers: [AppController] })(AppModule)

  const app = await NestFactory.create(AppModule, platform, { rawBody: true, logger: ['error'] })
  app.setGlobalPrefix('api', { exclude: ['ready'] })
  await app.listen(port, '127.0.0.1')
  return { port: portOf(app.getHttpServer()), stop: () => app.close() }
}
