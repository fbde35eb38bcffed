/** Makes a fake SDK slow. The test kit calls it inside a service, where timers use virtual time. */
export function latency(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
