import { Controller, Module, Param, Post } from '@nestjs/common'
import { placeOrder, start } from './program'

@Controller('orders')
export class OrdersController {
  @Post(':id')
  async place(@Param('id') id: string): Promise<void> {
    await placeOrder(id)
  }
}

@Module({ controllers: [OrdersController] })
export class AppModule {
  private stop?: () => Promise<void>

  async onApplicationBootstrap(): Promise<void> {
    this.stop = await start()
  }

  async onApplicationShutdown(): Promise<void> {
    await this.stop?.()
  }
}
