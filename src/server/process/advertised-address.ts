import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os'

/** An address to listen on that is nobody's to connect to: all of this machine's. */
export const isUnspecified = (host: string): boolean => /^(?:0(?:\.0){0,3}|\[?[0:]*:[0:]*\]?)$/.test(host)

/** `host:port` as others are told it. */
export function advertisedAddress({ host, port }: { readonly host: string; readonly port: number }): string {
  const reported = advertisedHost(host)
  return reported.includes(':') ? `[${reported}]:${port}` : `${reported}:${port}`
}

type Interfaces = NodeJS.Dict<readonly Pick<NetworkInterfaceInfo, 'address' | 'family' | 'internal'>[]>

/**
 * What others are told of a host that a node listens on. In place of all addresses it is this machine's first one that others can
 * reach, as it is now: a container or a machine with DHCP may have another at its next start.
 */
export function advertisedHost(host: string, interfaces: Interfaces = networkInterfaces()): string {
  if (!isUnspecified(host)) return host
  const all = Object.values(interfaces).flatMap((addresses) => addresses ?? [])
  const outside = all.filter(({ address, internal }) => !internal && !/^(?:fe80|169\.254\.)/i.test(address))
  return outside.find(({ family }) => family === 'IPv4')?.address ?? outside[0]?.address ?? '127.0.0.1'
}
