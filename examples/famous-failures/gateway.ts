/** Calls etcd's JSON gateway, without Dure's client. */
export async function askEtcd<Answer>(endpoint: string, path: string, body: object = {}): Promise<Answer> {
  const response = await fetch(`http://${endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`)
  return (await response.json()) as Answer
}
