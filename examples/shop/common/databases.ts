import { type ServiceName, serviceNames } from './service.ts'
import { isPostgresUrl } from './store.ts'

/** Parses the values of `--database`, such as `payment=postgres://…`. The URL may be omitted. */
export function parseDatabases(values: readonly string[] = []): Map<ServiceName, string | undefined> {
  return new Map(
    values.map((value) => {
      const [given, url] = value.split(/=(.*)/)
      const name = serviceNames.find((each) => each === given)
      // The messages omit the value, which may contain a password.
      if (name === undefined)
        throw new Error(`--database names no service: use NAME=URL, with one of ${serviceNames.join(', ')}`)
      if (url !== undefined && !isPostgresUrl(url))
        throw new Error(`--database ${name} has no PostgreSQL URL: use ${name}=postgres://…`)
      return [name, url]
    }),
  )
}
