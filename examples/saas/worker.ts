/** A worker process. Run as many as you need: they share the jobs, the schedules and the sagas. */
import { logger, onShutdown } from './connections.ts'
import { workOnDigests } from './features/digests.ts'
import { workOnExports } from './features/exports.ts'
import { workOnMails } from './features/mails.ts'
import { onboarding } from './features/onboarding.ts'
import { workOnSearch } from './features/search.ts'
import { workOnWebhooks } from './features/webhooks.ts'

await Promise.all([
  workOnMails(),
  workOnWebhooks(),
  workOnSearch(),
  workOnExports(),
  workOnDigests(),
  onboarding.work(),
])

onShutdown()
logger.info('ready')
