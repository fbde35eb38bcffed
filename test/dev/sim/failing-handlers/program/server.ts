/** An unmodified program: `/items/ID` works, `/bug` throws, and `/busy` sheds load. */
export function fetch(request: Request): Response {
  const { pathname } = new URL(request.url)
  if (pathname === '/bug') throw new TypeError('a bug in the program')
  if (pathname === '/busy') return new Response('later', { status: 503 })
  if (pathname === '/taken') return new Response('taken', { status: 409 })
  return new Response(null, { status: pathname.startsWith('/items/') ? 200 : 404 })
}
