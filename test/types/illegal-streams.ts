/** Uses of streams that must not compile. None of this code runs. */
import type { StreamWriter } from 'holdfast/event-sourcing'
import { account } from '../extensions/event-sourcing/streams/accounts.ts'

/** Each statement has one error. */
export async function misuse(streams: StreamWriter): Promise<void> {
  const [data, options] = [{ account: 'a' }, { expectedVersion: 0 }]
  // @ts-expect-error -- The type of an event determines its data.
  await streams.append(account, 'a', { type: 'deposited', data }, options)
  // @ts-expect-error -- The stream has no such event.
  await streams.append(account, 'a', { type: 'closed', data }, options)
  // @ts-expect-error -- An append must state its expected version.
  await streams.append(account, 'a', { type: 'forgotten', data })
}
