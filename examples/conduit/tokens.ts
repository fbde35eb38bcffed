/**
 * The users service signs tokens with a shared secret, and every service verifies them.
 *
 * `holdfast dev`, the test kit and the simulator supply `HOLDFAST_JWT_SECRET`.
 */
import { configuration, type Use } from 'holdfast'
import { jwt } from 'holdfast/jwt'
import { SignJWT } from 'jose/jwt/sign'
import { z } from 'zod'

const AUDIENCE = 'conduit'

export const tokenSettings = configuration('tokens', z.object({ HOLDFAST_JWT_SECRET: z.string() }))

export const authenticate = jwt({ scheme: 'Token', algorithms: ['HS256'], audience: AUDIENCE })

export function issueToken(use: Use, userId: string): Promise<string> {
  return new SignJWT({ sub: userId, aud: AUDIENCE })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1d')
    .sign(Buffer.from(use(tokenSettings).HOLDFAST_JWT_SECRET))
}
