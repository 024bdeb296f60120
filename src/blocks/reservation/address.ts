import { checkResourceName } from '../../foundation/resource-name.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { describedUrl } from '../service/service-rows.ts'

/**
 * A participant in the service registry. Each request goes to an instance that is registered at that time, so a hold
 * is confirmed or cancelled even if the instance that placed it has gone.
 */
export interface ServiceParticipant {
  /** The name under which its instances call `dure.service(name).register`. They must share one store. */
  readonly service: string
  /** The route of its `participant`, such as `/hold`. */
  readonly path: string
}

/** The stored address of a participant. */
export interface Address {
  /** With `service`, only the path. A worker that does not know `service` therefore sends nothing, and retries. */
  readonly url: string
  readonly service?: string
}

export function addressOf(participant: string | ServiceParticipant): Address {
  if (typeof participant === 'object' && participant !== null && 'service' in participant) {
    const { service, path } = participant
    checkResourceName('service', service)
    if (typeof path !== 'string' || !/^\/(?!\/)/.test(path))
      refuseArgument(`the path of the participant is ${describedUrl(path)}`, 'use a path such as "/hold"')
    return { url: path, service }
  }
  const parsed =
    typeof participant === 'string' && URL.canParse(participant) ? new URL(participant) : undefined
  if (parsed && /^https?:$/.test(parsed.protocol) && !parsed.username && !parsed.password)
    return { url: participant }
  return refuseArgument(
    `the URL of the participant is ${describedUrl(participant)}`,
    'use a URL that begins with http:// or https://, without credentials, or { service, path }',
  )
}
