import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os'

/** Whether a host is a wildcard such as `0.0.0.0`, which can be listened on but not connected to. */
export const isUnspecified = (host: string): boolean => /^(?:0(?:\.0){0,3}|\[?[0:]*:[0:]*\]?)$/.test(host)

/** The `host:port` that a node advertises to others. */
export function advertisedAddress({ host, port }: { readonly host: string; readonly port: number }): string {
  const reported = advertisedHost(host)
  return reported.includes(':') ? `[${reported}]:${port}` : `${reported}:${port}`
}

type Interfaces = NodeJS.Dict<readonly Pick<NetworkInterfaceInfo, 'address' | 'family' | 'internal'>[]>

/**
 * The host to advertise for a listening address. A wildcard becomes this machine's first external address. It is
 * looked up at each start, because a container or a DHCP host may get a new one.
 */
export function advertisedHost(host: string, interfaces: Interfaces = networkInterfaces()): string {
  if (!isUnspecified(host)) return host
  const all = Object.values(interfaces).flatMap((addresses) => addresses ?? [])
  const outside = all.filter(({ address, internal }) => !internal && !/^(?:fe80|169\.254\.)/i.test(address))
  return outside.find(({ family }) => family === 'IPv4')?.address ?? outside[0]?.address ?? '127.0.0.1'
}
