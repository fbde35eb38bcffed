/**
 * Conduit, the blogging API of the RealWorld project, as three services.
 *
 * ```text
 *  feed ──previews──▶ articles ──profiles, findId──▶ users
 *   ▲ ▲                  │                             │
 *   │ └~~published, removed                            │
 *   └~~~~followed, unfollowed~~~~~~~~~~~~~~~~~~~~~~~~~~┘
 * ```
 *
 * Each service has its own database. `──▶` is a call, and `~~▶` is an event.
 */
import { system } from 'holdfast/services'
import { articlesService } from './articles/service.ts'
import { errors } from './errors.ts'
import { feedService } from './feed/service.ts'
import { usersService } from './users/service.ts'

export const conduit = system('conduit', {
  services: [usersService, articlesService, feedService],
  http: { basePath: '/api', cors: { origins: '*' }, errorBody: errors, validationStatus: 422 },
})
