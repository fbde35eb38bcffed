/**
 * The market's users, who sign in with a JSON Web Token.
 *
 * `holdfast dev` trusts the tokens that `holdfast token` prints. Anywhere else, the services refuse
 * to start until `HOLDFAST_JWT_ISSUER` and `HOLDFAST_JWT_JWKS` name an identity provider.
 */
import { jwt } from 'holdfast/jwt'
import { z } from 'zod'

export const User = z.object({ id: z.string(), isStaff: z.boolean() })

export const authenticate = jwt({
  audience: 'market',
  toPrincipal: (claims) => ({ id: claims.sub, isStaff: claims['staff'] === true }),
})
