/** Starts a run once, and streams its output. */
import { toServerSentEvents } from 'holdfast'
import { redirect } from 'next/navigation'
import { type NextRequest, NextResponse } from 'next/server'
import { db, greeting, holdfast } from '../../../greetings'

interface Context {
  readonly params: Promise<{ id: string }>
}

export async function POST(request: NextRequest, { params }: Context): Promise<Response> {
  const { id } = await params
  return holdfast.respondOnce(request, { db, caller: 'ada' }, async ({ tx }) => {
    await holdfast.in(tx).workflows.start(greeting, id)
    if (id === 'thrown') redirect('/')
    const response = NextResponse.json(await request.json(), { status: 201 })
    response.cookies.set('session', 'secret')
    return response
  })
}

export async function GET(request: Request, { params }: Context): Promise<Response> {
  const after = request.headers.get('last-event-id')
  return toServerSentEvents(holdfast.workflows.watch(greeting, (await params).id, { after }))
}
