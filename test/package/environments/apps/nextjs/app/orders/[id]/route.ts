import { placeOrder } from '../../../program'

export async function POST(_: Request, { params }: { params: Promise<{ id: string }> }) {
  await placeOrder((await params).id)
  return new Response()
}
