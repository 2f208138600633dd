/** Bull Board shows the message of an error in the browser, and replies with its `statusCode`. */
function throwWithStatus(statusCode: number, message: string): never {
  throw Object.assign(new Error(message), { statusCode });
}

export function throwBadRequest(message: string): never {
  return throwWithStatus(400, message);
}

/** Gives the status 400 to an error that the user's input has caused. */
export function rethrow(error: Error & { readonly code?: string }): never {
  if (error.code === 'BAD_REQUEST') throwBadRequest(error.message);
  throw error;
}

export function throwUnsupported(action: string, remedy: string): never {
  return throwBadRequest(`raftmq does not support ${action}; ${remedy}`);
}

/** Reports that the state of a job or queue does not allow the action. */
export function throwConflict(message: string): never {
  return throwWithStatus(409, message);
}
