/**
 * Whether this version's responses to progress requests follow all earlier changes. Before 3.4.25 and 3.5.8
 * they could overtake changes in flight (etcd-io/etcd#15220), so they only show that etcd is alive.
 */
export function hasExactProgress(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(/[.-]/).map(Number)
  if (major !== 3) return major > 3
  if (minor === 4) return patch >= 25
  return minor === 5 ? patch >= 8 : minor > 5
}
