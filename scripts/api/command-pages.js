export const renderCommandPages = () => [];
