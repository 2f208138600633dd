export const renderProtocolPages = () => [];
